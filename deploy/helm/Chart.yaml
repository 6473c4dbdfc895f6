apiVersion: v2
name: doubledutch
description: A distributed lock service, replicated with Raft
type: application
version: 0.3.0
