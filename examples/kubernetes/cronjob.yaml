# A nightly campaign inside the cluster. Replace the namespace, the cluster's name and the image.
# The service account is that of `kafka-chaos init --kubernetes kafka/my-cluster`.
apiVersion: v1
kind: ConfigMap
metadata: {name: kafka-chaos, namespace: kafka}
data:
  night.yaml: |
    kubernetes: kafka/my-cluster
    context: in-cluster
    workload: [send_poll, consumer_group, transactional]
    duration: 5m
    # These checkers need agent-image.
    skip: [corrupt-batch, deadlock]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: kafka-chaos-runs, namespace: kafka}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20Gi}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: kafka-chaos, namespace: kafka}
spec:
  schedule: "0 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A verdict other than VALID fails the Job, and must not start the campaign again.
      backoffLimit: 0
      template:
        spec:
          serviceAccountName: kafka-chaos
          restartPolicy: Never
          # Time to heal the faults and to delete the topics.
          terminationGracePeriodSeconds: 300
          # A Service named kafka-chaos would set KAFKA_CHAOS_PORT, which is a setting.
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            fsGroup: 1001
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: kafka-chaos
              image: REGISTRY/kafka-chaos
              args: [nightly, /night/night.yaml, --budget, 2h, --store, /runs]
              resources:
                requests: {cpu: "1", memory: 4Gi}
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: night, mountPath: /night}
                - {name: runs, mountPath: /runs}
          volumes:
            - {name: night, configMap: {name: kafka-chaos}}
            - {name: runs, persistentVolumeClaim: {claimName: kafka-chaos-runs}}
