"""What a host needs: packages, files, services and kernel settings. Pure."""
