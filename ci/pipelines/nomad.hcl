# A suite on a Nomad cluster: four shards as one batch job. Each allocation starts whole clusters inside itself.
#
#   nomad job run ci/pipelines/nomad.hcl
#
# Results go to the host volume `stormglass`, which all Nomad clients must share. Merge them wherever it is mounted:
#
#   stormglass merge shard-*/suite-nightly --out night
job "stormglass" {
  type        = "batch"
  datacenters = ["*"]

  group "shard" {
    count = 4

    # A shard that found a violation must not be run again.
    restart {
      attempts = 0
      mode     = "fail"
    }
    reschedule {
      attempts  = 0
      unlimited = false
    }

    volume "results" {
      type   = "host"
      source = "stormglass"
    }

    task "suite" {
      driver = "docker"

      config {
        image      = "stormglass"
        privileged = true
        entrypoint = ["sh", "-c"]
        args = [
          "exec stormglass suite /suites/nightly.toml --shard $((NOMAD_ALLOC_INDEX + 1))/4 --jobs 2 --budget 80m --retry-harness 1 --resume --out /results/shard-$NOMAD_ALLOC_INDEX",
        ]
      }

      volume_mount {
        volume      = "results"
        destination = "/results"
      }

      resources {
        cpu    = 4000
        memory = 8192
      }
    }
  }
}
