# Makes Grafana load the dashboard that compose.yaml mounts.
apiVersion: 1
providers:
  - name: MetaStore
    type: file
    options:
      path: /etc/grafana/dashboards
