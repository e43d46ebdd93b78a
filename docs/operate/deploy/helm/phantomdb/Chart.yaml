apiVersion: v2
name: phantomdb
description: A PhantomDB cluster, and optionally the programs that scale it and back it up
type: application
version: 0.4.0
kubeVersion: ">=1.27.0-0"
