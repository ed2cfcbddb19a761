"""Sentinels, and servers without slots, in memory and in virtual time. `tests/contract` compares them with real ones."""
