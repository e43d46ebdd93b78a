apiVersion: v2
name: phantomdb
description: A PhantomDB cluster, and optionally the program that scales it
type: application
version: 0.1.0
kubeVersion: ">=1.27.0-0"
