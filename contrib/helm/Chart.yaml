apiVersion: v2
name: etcdkit
description: An etcd cluster of one, three or five etcdkit members
version: 0.3.0
