# Installs or upgrades the schema, and applies rowbell.yaml. A Job cannot be changed, so it removes itself for the next rollout.
apiVersion: batch/v1
kind: Job
metadata:
  name: rowbell-apply
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 300
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: rowbell
          image: rowbell
          command: [rowbell, apply, --migrate, --file, /etc/rowbell/rowbell.yaml]
          envFrom:
            - secretRef: {name: rowbell-apply}
          volumeMounts:
            - {name: file, mountPath: /etc/rowbell, readOnly: true}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - name: file
          configMap: {name: rowbell-file}
