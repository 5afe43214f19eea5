"""Deploys of a service that embeds a cluster, with real processes in network namespaces."""
