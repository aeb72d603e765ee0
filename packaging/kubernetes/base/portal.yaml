# The portal runs only if your overlay asks for it:
#   replicas: [{name: rowbell-portal, count: 2}]
# Its Secret holds the DATABASE_URL of a login without rights, and never the sealing key (docs/setup/production.md#the-portal).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rowbell-portal
spec:
  selector:
    matchLabels: {app.kubernetes.io/component: portal}
  template:
    metadata:
      labels: {app.kubernetes.io/component: portal}
    spec:
      containers:
        - name: rowbell
          command: [rowbell-portal]
          envFrom:
            - secretRef: {name: rowbell-portal}
          env:
            - {name: ROWBELL_LISTEN, value: "[::]:8090"}
          ports:
            - {name: http, containerPort: 8090}
          # Keep accepting clients until the ingress has removed this pod.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
---
apiVersion: v1
kind: Service
metadata:
  name: rowbell-portal
spec:
  selector: {app.kubernetes.io/component: portal}
  ports:
    - {name: http, port: 8090, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rowbell-portal
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: portal}
