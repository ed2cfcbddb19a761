"""Moves slots between primaries: key by key, or with the atomic migration of Valkey or Redis."""
