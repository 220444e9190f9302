# Three members on one host, for development and trials. See docs/deploy/containers.md.
x-member: &member
  image: ${ETCDKIT_IMAGE:-localhost/etcdkit}
  user: "999:999"
  cap_drop: [ALL]
  mem_limit: 1g
  restart: unless-stopped
  healthcheck:
    test: etcdctl endpoint health
    interval: 10s
    timeout: 10s
    start_period: 30s

x-cluster: &cluster
  ETCD_AUTO_JOIN: "true"
  ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379

# There is no TLS and no password, so the ports are published on loopback only.
services:
  etcd1:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: etcd1
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["etcd1:/var/lib/etcdkit"]
  etcd2:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: etcd2
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["etcd2:/var/lib/etcdkit"]
  etcd3:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: etcd3
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["etcd3:/var/lib/etcdkit"]

volumes:
  etcd1:
  etcd2:
  etcd3:
