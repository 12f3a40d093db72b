"""The code of ci/stand-ins. Start with `catalog`, which lists the images.

machine    the programs and packages that images are made of
layer      the files of an image
common     what all images share
stores     recipes for Redis, etcd, ZooKeeper and Consul
databases  recipes for PostgreSQL, MySQL, MariaDB and MongoDB
brokers    recipes for NATS and RabbitMQ
proxies    recipes for nginx, HAProxy and PgBouncer
runtimes   recipes for a shell, Python, Patroni and musl
archives   the format of `docker save`
cache      built and pulled images on the disk
"""
