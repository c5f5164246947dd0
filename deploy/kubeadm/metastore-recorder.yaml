# A static pod that records the changes of the etcd that kubeadm has set up on this host. Copy it to /etc/kubernetes/manifests/.
# It is static, so that no mistake in the cluster can delete it. See docs/operations/undo-etcd.md.
apiVersion: v1
kind: Pod
metadata:
  name: metastore-recorder
  namespace: kube-system
spec:
  hostNetwork: true
  priorityClassName: system-cluster-critical
  containers:
    - name: recorder
      # The image of deploy/docker/Dockerfile, in your registry.
      image: metastore:0.4.0
      command:
        - metastore
        - record
        - /var/lib/metastore-changes
        - --change-log-exclude=/registry/leases/,/registry/events/
        - --metrics-addr=127.0.0.1:2383
      # These are variables instead of flags, so that they also apply to the commands of "kubectl exec".
      env:
        - { name: METASTORE_ENDPOINTS, value: "https://127.0.0.1:2379" }
        - { name: METASTORE_CACERT, value: /etc/kubernetes/pki/etcd/ca.crt }
        - { name: METASTORE_CERT, value: /etc/kubernetes/pki/etcd/healthcheck-client.crt }
        - { name: METASTORE_KEY, value: /etc/kubernetes/pki/etcd/healthcheck-client.key }
        - { name: XDG_STATE_HOME, value: /tmp }
      resources:
        requests: { cpu: 100m, memory: 150Mi }
      securityContext:
        # Only root can read kubeadm's keys.
        runAsUser: 0
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
        seccompProfile: { type: RuntimeDefault }
      # The files are mounted one by one, because their directory also has the key of the CA.
      volumeMounts:
        - { name: ca, mountPath: /etc/kubernetes/pki/etcd/ca.crt, readOnly: true }
        - { name: cert, mountPath: /etc/kubernetes/pki/etcd/healthcheck-client.crt, readOnly: true }
        - { name: key, mountPath: /etc/kubernetes/pki/etcd/healthcheck-client.key, readOnly: true }
        - { name: changes, mountPath: /var/lib/metastore-changes }
        - { name: tmp, mountPath: /tmp }
  volumes:
    - { name: ca, hostPath: { path: /etc/kubernetes/pki/etcd/ca.crt, type: File } }
    - { name: cert, hostPath: { path: /etc/kubernetes/pki/etcd/healthcheck-client.crt, type: File } }
    - { name: key, hostPath: { path: /etc/kubernetes/pki/etcd/healthcheck-client.key, type: File } }
    - { name: changes, hostPath: { path: /var/lib/metastore-changes, type: DirectoryOrCreate } }
    - { name: tmp, emptyDir: {} }
