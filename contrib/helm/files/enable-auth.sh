# Succeeds only if the member at the URL $1 has authentication on. Turns it on, with root's password from the file $2.
# A new cluster needs none of that: this is for one that has been in use.
# Several pods may run this at once, and it may be killed at any step.
# The URL is the pod's own loopback address, which the certificate need not have.
export ETCDCTL_ENDPOINTS="$1"
case $1 in https:*) export ETCDCTL_INSECURE_SKIP_TLS_VERIFY=true ;; esac

# No login: a Secret with an outdated password must not take the cluster from its clients.
status=$(etcdctl auth status 2>&1)
case $status in
*"Status: true"* | *"etcdserver: user name "* | *"etcdserver: permission denied"*) exit 0 ;;
*"Status: false"*) ;;
*) echo "$status"; exit 1 ;;
esac

# Root's password never has a carriage return, not even in its middle.
password=$(python -c 'import sys; from etcdkit.base.password_file import read_password
sys.stdout.buffer.write(read_password(sys.argv[1]))' "$2" | tr -d '\r')
set_password() { printf '%s\n' "$password" "$password" | etcdctl user "$1" root; }
set_password add || set_password passwd || exit
etcdctl auth enable
