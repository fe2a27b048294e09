kind: Cluster
name: store
