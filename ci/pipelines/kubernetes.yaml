# Runs a suite on Kubernetes 1.31 or later: one pod for each of four shards, and one that merges and serves the results.
# Each pod starts its test clusters inside itself, so faults do not affect the Kubernetes network.
#
# Build the image from ci/pipelines/Containerfile and push it to a registry that the cluster can reach. The volume must
# be writable by several pods.
#
#   kubectl apply -f ci/pipelines/kubernetes.yaml
#   kubectl logs --follow pod/stormglass-results        # waits for the shards, and prints the table
#   kubectl port-forward pod/stormglass-results 7878    # every run, at http://localhost:7878
#   kubectl delete -f ci/pipelines/kubernetes.yaml      # also deletes the results
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: stormglass-results
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 20Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: stormglass
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  # A finished shard succeeds whatever its verdicts are. An evicted pod resumes its shard.
  backoffLimitPerIndex: 2
  maxFailedIndexes: 4
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: "True"
      - action: FailIndex
        onExitCodes:
          containerName: suite
          operator: In
          values: [1, 2, 3, 254, 255]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: suite
          image: stormglass:latest
          imagePullPolicy: IfNotPresent
          command: ["sh", "-c"]
          args:
            - >-
              exec stormglass suite /suites/nightly.toml --shard "$((JOB_COMPLETION_INDEX + 1))/4"
              --jobs 2 --budget 80m --retry-harness 1 --resume --out "/results/shard-$JOB_COMPLETION_INDEX"
          # Or, where the cluster has user namespaces for pods: hostUsers: false in the pod's spec, and here
          # capabilities SYS_ADMIN and NET_ADMIN with an unconfined seccomp profile instead of privileged.
          securityContext:
            privileged: true
          resources:
            requests:
              cpu: "2"
              memory: 4Gi
            limits:
              memory: 8Gi
          volumeMounts:
            - name: results
              mountPath: /results
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: stormglass-results
---
apiVersion: v1
kind: Pod
metadata:
  name: stormglass-results
spec:
  restartPolicy: Never
  containers:
    - name: results
      image: stormglass:latest
      imagePullPolicy: IfNotPresent
      command: ["sh", "-c"]
      args:
        - |
          # Waits up to 2.5 hours, then reports unfinished shards as missing.
          for minute in $(seq 150); do
            [ "$(ls /results/shard-*/suite-nightly/results.json 2>/dev/null | wc -l)" -eq 4 ] && break
            sleep 60
          done
          stormglass merge /results/shard-*/suite-nightly --out /results/night
          echo "exit code $?"
          exec stormglass serve /results
      volumeMounts:
        - name: results
          mountPath: /results
  volumes:
    - name: results
      persistentVolumeClaim:
        claimName: stormglass-results
