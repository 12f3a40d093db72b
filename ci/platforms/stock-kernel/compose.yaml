# AppArmor lets a sidecar trace only processes of its own profile, so the two servers need different sidecars.
services:
  confined:
    image: redis:7
    restart: always
    command: [redis-server, --appendonly, "yes", --appendfsync, always]
  unconfined:
    image: redis:7
    restart: always
    command: [redis-server, --replicaof, confined, "6379"]
    security_opt: [apparmor=unconfined]
