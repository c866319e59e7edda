# Amazon EKS with an overlay network, whose pods the API server cannot reach.
webhook:
  hostNetwork: true
  # Both must be free on the nodes.
  port: 10270
  metricsPort: 10271
