"""Imports: data of other servers, copied into running ones. Nothing here knows where a source comes from."""
