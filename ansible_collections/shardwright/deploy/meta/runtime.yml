---
requires_ansible: ">=2.16.1,<2.23"
