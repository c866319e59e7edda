apiVersion: v2
name: stand-in
description: Runs e2e/cmd/draplugin, with those values of NVIDIA's chart that the guide sets.
version: 1.0.0
