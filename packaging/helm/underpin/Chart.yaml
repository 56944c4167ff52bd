apiVersion: v2
name: underpin
description: An Underpin cluster that serves Redis, ZooKeeper, Kafka, MySQL, S3 and gRPC clients
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"
