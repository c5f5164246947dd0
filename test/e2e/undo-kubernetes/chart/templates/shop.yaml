# The Service web responds with the greeting, and the Service db with the files of a volume.
{{- if .Values.enabled }}
apiVersion: v1
kind: ConfigMap
metadata: { name: app-config }
data: { color: blue }
---
apiVersion: v1
kind: Secret
metadata: { name: password }
stringData: { password: first }
{{- if not .Values.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec:
  storageClassName: {{ .Release.Namespace }}
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 1Gi } }
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  revisionHistoryLimit: 1
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: { runAsUser: 0 }
      containers:
        - name: web
          image: {{ .Values.image }}
          imagePullPolicy: Never
          command: [sh, -c, "echo -n $GREETING > /index.html; exec httpd -f -p 8080"]
          env: [{ name: GREETING, value: {{ .Values.greeting }} }]
          envFrom: [{ configMapRef: { name: app-config } }, { secretRef: { name: password } }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
spec:
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: db
          image: {{ .Values.image }}
          imagePullPolicy: Never
          command: [httpd, -f, -p, "8080", -h, /data]
          volumeMounts: [{ name: data, mountPath: /data }]
      volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: migrate }
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{ name: migrate, image: "{{ .Values.image }}", imagePullPolicy: Never, command: [sleep, "0"] }]
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { type: NodePort, selector: { app: web }, ports: [{ port: 8080 }] }
---
apiVersion: v1
kind: Service
metadata: { name: db }
spec: { selector: { app: db }, ports: [{ port: 8080 }] }
{{- end }}
