cluster=cache
host=h1
config_root=/etc/shardwright/cache
data_root=/var/lib/shardwright/cache
run_root=/run/shardwright/cache
server=/usr/bin/valkey-server
user=shardwright
mode=sentinel
platform=hosts
standalone=''
sentinels='192.0.2.1:26379 192.0.2.2:26379 192.0.2.3:26379' # address:port
servers='192.0.2.1:6379 192.0.2.2:6379 192.0.2.3:6379'
primary_name=cache
sentinel_secret=/etc/shardwright-secret/sentinel.conf # in a pod
primary_zone='' # its servers
keeps='replicaof slaveof' # the directives that the server writes itself
leaving='' # whether this host leaves a deployment with Sentinels
tls_offset=0
bus_offset=10000
dns_certificates=''
modules=''
own_program=''
selinux=''
exposed='' # the type of the Services for clients outside Kubernetes
layout=$(printf '%s\n' 'mode sentinel' 'service_manager systemd' 'paths.config /etc/shardwright' 'paths.run /run/shardwright')
inside='' outside='' # no NAT
# version: 0.8.0
