---
namespace: holdfast
name: cluster
version: 0.9.0
description: Install Holdfast, form a cluster, apply its services, and upgrade it node by node
readme: README.md
authors:
  - The Holdfast authors
license:
  - Apache-2.0
repository: https://github.com/holdfast-ha/holdfast
tags:
  - linux
  - infrastructure
  - storage
build_ignore:
  - .ansible-lint
