# The metrics of all processes, including those that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: rowbell-admin
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: rowbell}
  ports:
    - {name: admin, port: 9090, targetPort: admin}
