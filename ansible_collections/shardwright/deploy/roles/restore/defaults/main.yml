---
# These older names still work. meta/argument_specs.yml lists the variables shardwright_*.
restore_spec: "{{ shardwright_spec | default('') }}"
restore_options: []
