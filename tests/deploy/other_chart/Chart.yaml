apiVersion: v2
name: etcd
description: Upstream's etcd with the names, labels, user and folder that Bitnami's chart gives it
version: 1.0.0
