# shellcheck shell=sh disable=SC2034,SC2154
# Without -cert_chain, openssl sends no intermediate certificates.
# If certificates may lack addresses, it accepts every certificate of the CA, as the servers do among themselves.
connect() {
    [ -n "$dns_certificates" ] && certified='' || certified=$1
    [ "$1" != "${outside-}" ] || set -- "$inside" "$2"
    case $1 in *:*) place=[$1]:$2 ;; *) place=$1:$2 ;; esac
    timeout "$patience" openssl s_client -quiet -verify_quiet -verify_return_error -no_check_time ${certified:+-verify_ip "$certified"} \
        -connect "$place" -CAfile "$config_root/ca.crt" -cert "$config_root/server.pem" -key "$config_root/server.pem" \
        -cert_chain "$config_root/server.pem"
}

client=openssl
hang_up='*end' # not all Sentinels know QUIT, but they close the connection after a malformed request
can_connect() { command -v openssl >/dev/null; }
