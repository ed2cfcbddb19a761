---
# Path of cluster.yml on the control machine. The inventory plugin shardwright.deploy.spec sets it.
host_spec: "{{ shardwright_spec | default('') }}"

# Seconds to wait for another process that installs packages.
host_apt_lock_wait: "{{ shardwright_apt_lock_wait | default(120) }}"

# Hazards that you allow in addition to shardwright_allow, such as restores-identity.
host_allow: "{{ cluster_allow | default([]) }}"
