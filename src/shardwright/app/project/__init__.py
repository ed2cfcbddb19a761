"""The files of a user's project: finds environments, and writes new ones, manifests and images."""
