apiVersion: apps/v1
kind: Deployment
metadata:
  name: rowbell-relay
spec:
  selector:
    matchLabels: {app.kubernetes.io/component: relay}
  template:
    metadata:
      labels: {app.kubernetes.io/component: relay}
    spec:
      containers:
        - name: rowbell
          command: [rowbell-relay]
          envFrom:
            - secretRef: {name: rowbell-relay}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rowbell-relay
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: relay}
