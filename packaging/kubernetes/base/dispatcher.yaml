apiVersion: apps/v1
kind: Deployment
metadata:
  name: rowbell-dispatcher
spec:
  selector:
    matchLabels: {app.kubernetes.io/component: dispatcher}
  template:
    metadata:
      labels: {app.kubernetes.io/component: dispatcher}
    spec:
      containers:
        - name: rowbell
          command: [rowbell-dispatcher]
          envFrom:
            - secretRef: {name: rowbell-dispatcher}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rowbell-dispatcher
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: dispatcher}
