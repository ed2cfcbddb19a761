"""The client of the API server: logins, connections, requests, and streams to pods."""
