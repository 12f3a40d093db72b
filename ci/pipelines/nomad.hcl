# A campaign on a Nomad cluster. The script beside this file sets the variables and returns the verdict:
#
#   ci/pipelines/nomad-suite /suites/nightly.toml --shards 20 --image registry.example.org/stormglass:0.8.0
#
# Add your cluster's constraints, node pool, registry login and secrets here. See docs/ci/pipelines.md.

variables {
  image    = "registry.example.org/stormglass:0.8.0"
  name     = "nightly"
  campaign = "unset"
  volume   = "stormglass"
  cpu      = 4000
  memory   = 8192
}

variable "suite" {
  description = "The arguments of `stormglass suite`"
  type        = list(string)
  default     = ["/suites/nightly.toml"]
}

job "stormglass" {
  type        = "batch"
  datacenters = ["*"]

  # A step is `prepare`, a shard such as `3/20`, or `merge`. Each is a job of its own, because Nomad does not replace a
  # drained batch allocation, and only a whole job can be dispatched again.
  parameterized {
    meta_required = ["step"]
    payload       = "forbidden"
  }

  group "step" {
    # The client may be the cause of a failure, so retry on another one.
    restart {
      attempts = 0
      mode     = "fail"
    }
    reschedule {
      attempts       = 2
      interval       = "168h"
      delay          = "5s"
      delay_function = "constant"
      unlimited      = false
    }

    volume "results" {
      type   = "host"
      source = var.volume
    }

    task "stormglass" {
      driver = "docker"

      # The time to record the runs under way. Clients allow at most 30 s by default.
      kill_timeout = "30s"

      config {
        image      = var.image
        privileged = true
        entrypoint = ["sh", "/local/step.sh"]
        args       = var.suite
      }

      env {
        CAMPAIGNS = "/stormglass/results/${var.name}"
        CAMPAIGN  = var.campaign
        IMAGE     = var.image
      }

      volume_mount {
        volume      = "results"
        destination = "/stormglass/results"
      }

      resources {
        cpu    = var.cpu
        memory = var.memory
      }

      template {
        destination = "local/step.sh"
        data        = <<-END
          directory=$CAMPAIGNS/$CAMPAIGN
          marker=$directory/.$NOMAD_JOB_PARENT_ID
          reply=$NOMAD_ALLOC_DIR/data
          trap 'kill $!; wait; exit 143' TERM

          prepare() {
            stormglass suite "$@" --campaign "$CAMPAIGN" --list >/dev/null || return
            tar -czf /dev/null -C "$NOMAD_TASK_DIR" . || return 127
            [ -d "$directory" ] || previous=$(readlink "$CAMPAIGNS/.latest")
            if ! mkdir -p "$directory" || ! touch "$marker"; then
              echo "cannot write to the volume; give the container's user write access (NFS: no_root_squash)"
              return 254
            fi
            # The plan does not cover the system under test, so stored results would pass for another image's.
            [ -s "$directory/image" ] || echo "$IMAGE" >"$directory/image"
            if [ "$(cat "$directory/image")" != "$IMAGE" ]; then
              echo "campaign $CAMPAIGN began with $(cat "$directory/image"); pass that --image, or a new --campaign"
              return 254
            fi
            [ -z "$previous" ] || ln -s "../$previous" "$directory/previous"
          }

          # On a disk of one client, an attempt and its violations would be hidden from the merge.
          require_shared_volume() {
            for _ in 1 2 3 4 5; do
              # Listing a directory refreshes an NFS client's cache of absent names.
              ls "$CAMPAIGNS/.." "$CAMPAIGNS" "$directory" >/dev/null 2>&1
              [ -e "$marker" ] && return
              sleep 1
            done
            echo "the volume is not shared; mount the same network file system on all clients that offer it" >&2
            exit 254
          }

          merge() {
            # Merging an old campaign again must not cut the later ones from the trend.
            [ -d "$directory/merged" ] && first=false || first=true
            stormglass merge "$directory/attempts" --campaign "$CAMPAIGN" --previous "$directory/previous" \
              --out "$directory/merged"
            verdict=$?
            [ $verdict -ne 254 ] || return 254
            tar -czf "$reply/archive" -C "$directory/merged" . && mv "$reply/archive" "$reply/merged.tar.gz"
            if $first; then ln -sfn "$CAMPAIGN/merged" "$CAMPAIGNS/.latest"; fi
            return $verdict
          }

          [ "$NOMAD_META_step" = prepare ] || require_shared_volume
          case $NOMAD_META_step in
          prepare | merge)
            "$NOMAD_META_step" "$@" >"$reply/output" 2>&1
            echo $? >"$reply/exit-code"
            # A client may delete the files of a finished allocation at once. The script stops the job after reading them.
            sleep 3600 &
            wait $!
            ;;
          *)
            stormglass suite "$@" --campaign "$CAMPAIGN" --shard "$NOMAD_META_step" --resume \
              --previous "$directory/previous" --out "$directory/attempts" &
            wait $!
            code=$?
            # Nomad retries every code but 0. The codes 1 to 3 are verdicts, which the merge reports.
            [ $code -le 3 ] || exit $code
            ;;
          esac
        END
      }
    }
  }
}
