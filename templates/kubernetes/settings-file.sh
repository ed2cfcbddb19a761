# shellcheck shell=sh disable=SC3028
# While a deploy tries new settings, a pod may have a file of its own.
settings_file() {
    if [ -f "/etc/shardwright/${HOSTNAME-}.conf" ]; then
        echo "/etc/shardwright/$HOSTNAME.conf"
    else
        echo /etc/shardwright/server.conf
    fi
}
