# Policies add up. To allow another port or peer, add a policy in your overlay.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: rowbell
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: rowbell}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports: [{port: admin}]
    - ports: [{port: http}] # only gateways and portals have this port
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53}
        - {port: 5432} # PostgreSQL
        - {port: 6432} # PgBouncer
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: rowbell-gateway
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/component: gateway}
  policyTypes: [Egress]
  egress:
    - ports:
        - {port: 6379} # Redis
        - {port: 443} # a JWK Set or a callout
---
# Webhooks can use any port. The dispatcher itself refuses private addresses (--allow-egress, --allow-customer-egress).
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: rowbell-dispatcher
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/component: dispatcher}
  policyTypes: [Egress]
  egress:
    - ports: [{protocol: TCP}]
