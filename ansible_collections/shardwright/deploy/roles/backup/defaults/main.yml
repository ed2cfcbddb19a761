---
# These older names still work. meta/argument_specs.yml lists the variables shardwright_*.
backup_spec: "{{ shardwright_spec | default('') }}"
backup_options: []
