"""The Services and NetworkPolicies through which clients reach the servers."""
