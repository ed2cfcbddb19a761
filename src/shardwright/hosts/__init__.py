"""The imports that inventories and deploy scripts of version 0.1.0 use."""
