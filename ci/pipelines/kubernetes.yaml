# Written by `stormglass suite --on kubernetes --print`. Submit it with `kubectl apply --server-side -f FILE`.
# Needs Kubernetes 1.31 or later, and a namespace that allows privileged pods.
# The last shard merges the results, so a Job is Complete only if its campaign passed.
# To change the number of shards, print the manifest again with another --shards.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: stormglass-nightly
  labels:
    app.kubernetes.io/component: results
    app.kubernetes.io/instance: stormglass-nightly
    app.kubernetes.io/name: stormglass
spec:
  accessModes:
    - ReadWriteMany
  resources:
    requests:
      storage: "20Gi"
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: stormglass-nightly
  labels:
    app.kubernetes.io/component: shards
    app.kubernetes.io/instance: stormglass-nightly
    app.kubernetes.io/name: stormglass
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 7
  jobTemplate:
    metadata:
      labels:
        app.kubernetes.io/component: shards
        app.kubernetes.io/instance: stormglass-nightly
        app.kubernetes.io/name: stormglass
    spec:
      activeDeadlineSeconds: 21600
      backoffLimitPerIndex: 3
      completionMode: Indexed
      completions: 4
      parallelism: 4
      podFailurePolicy:
        rules:
          - action: FailIndex
            onExitCodes:
              containerName: suite
              operator: In
              values: [1,2,3,126,127,254,255]
          - action: Ignore
            onPodConditions:
              - status: "True"
                type: DisruptionTarget
          - action: Ignore
            onExitCodes:
              containerName: suite
              operator: In
              values: [75]
      template:
        metadata:
          annotations:
            linkerd.io/inject: disabled
          labels:
            app.kubernetes.io/component: shards
            app.kubernetes.io/instance: stormglass-nightly
            app.kubernetes.io/name: stormglass
            sidecar.istio.io/inject: "false"
        spec:
          automountServiceAccountToken: false
          containers:
            - name: suite
              image: "registry.example.org/stormglass:0.8.0"
              command:
                - sh
                - "-c"
                - |
                  # The UID keeps a new Job from resuming an old one of the same name.
                  SUITE_CAMPAIGN=$SUITE_JOB-${SUITE_UID%%-*}
                  shard=$$((JOB_COMPLETION_INDEX + 1))
                  dir=$SUITE_RESULTS/$SUITE_CAMPAIGN
                  trap 'exit 143' TERM
                  mkdir -p "$dir/shard-$shard/pod-$SUITE_POD" || exit 255
                  set -- --campaign="$SUITE_CAMPAIGN" --shard="$shard/$SUITE_SHARDS" --resume --out="$dir/shard-$shard" "$@"
                  ended=$dir/ended-$SUITE_UID latest=$SUITE_RESULTS/latest stopped=
                  # The pod after the last retry only records that its shard has ended.
                  if [ "$SUITE_FAILURES" -gt 2 ]; then
                    { echo "shard $shard was killed too often; see its earlier pods"; exit 255; } &
                  else
                    stormglass suite --previous="$latest" "$@" &
                  fi
                  trap 'stopped=143; kill $! 2>/dev/null' TERM
                  wait $!
                  code=$?
                  if [ "$stopped" ]; then wait; code=143; fi
                  case $code in
                    0 | 1 | 2 | 3 | 126 | 127 | 254 | 255) mkdir -p "$ended/$shard" || exit 255 ;;
                    *) stopped=$code ;;
                  esac
                  [ "$shard" = "$SUITE_SHARDS" ] || exit "$code"

                  # The last shard waits for the others and gives the verdict.
                  until [ "$stopped" ] || [ "$$(ls "$ended" | wc -l)" -ge "$SUITE_SHARDS" ]; do
                    # If no shard is writing, the others may be waiting for this pod's resources.
                    if [ "$$(find "$dir" -mmin -1 -print -quit)" ]; then sleep 3; else stopped=75; fi
                  done
                  stormglass merge --campaign="$SUITE_CAMPAIGN" --previous="$latest" --out="$dir/merged" "$dir"/shard-*
                  verdict=$?
                  if [ "$stopped" ]; then exit "$stopped"; fi
                  ln -sfn "./$SUITE_CAMPAIGN/merged" "$latest"
                  exit $$((verdict ? verdict : code))
                - sh
              args:
                - --seed=campaign
                - --jobs=2
                - --budget=4800s
                - --keep=on-failure
                - --retry-harness=1
                - "--"
                - nightly.toml
              env:
                - name: SUITE_SHARDS
                  value: "4"
                - name: SUITE_RESULTS
                  value: /stormglass/results/nightly
                - name: SUITE_UID
                  valueFrom:
                    fieldRef:
                      fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']"
                - name: SUITE_POD
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.name
                - name: SUITE_JOB
                  valueFrom:
                    fieldRef:
                      fieldPath: "metadata.labels['batch.kubernetes.io/job-name']"
                - name: SUITE_FAILURES
                  valueFrom:
                    fieldRef:
                      fieldPath: "metadata.annotations['batch.kubernetes.io/job-index-failure-count']"
              resources:
                limits:
                  cpu: "2"
                  memory: "4Gi"
                requests:
                  cpu: "2"
                  memory: "4Gi"
              securityContext:
                privileged: true
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
                - name: results
                  mountPath: /stormglass/results
              workingDir: /suites
          enableServiceLinks: false
          restartPolicy: Never
          securityContext:
            runAsUser: 0
          terminationGracePeriodSeconds: 120
          volumes:
            - name: results
              persistentVolumeClaim:
                claimName: stormglass-nightly
      ttlSecondsAfterFinished: 604800
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
