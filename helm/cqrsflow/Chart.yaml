apiVersion: v2
name: cqrsflow
description: CQRS and event sourcing on Kafka
type: application
version: 0.2.0
appVersion: dev
# For preStop.sleep, because the image has no shell with a sleep command.
kubeVersion: ">=1.30.0-0"
home: https://github.com/cqrsflow/cqrsflow
sources:
  - https://github.com/cqrsflow/cqrsflow
annotations:
  artifacthub.io/license: Apache-2.0
