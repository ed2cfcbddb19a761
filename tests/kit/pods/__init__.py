"""Deployments on Kubernetes, their images and the chart."""
