#!/usr/bin/env bash
# Writes tls.crt and tls.key for the members of a namespace, with OpenSSL 3. It first makes a CA, unless ca.crt exists.
. "$(dirname "$0")/steps.sh"

[ $# = 1 ] && [[ $1 != -* ]] || fail "usage: $0 NAMESPACE"
# Python's default TLS settings refuse a CA without keyUsage.
[ -e ca.crt ] || openssl req -x509 -noenc -days 3650 -subj /CN=etcd-ca -keyout ca.key -out ca.crt \
  -addext keyUsage=critical,keyCertSign,cRLSign
openssl req -x509 -noenc -days 365 -subj /CN=etcd-member -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt \
  -addext basicConstraints=CA:false -addext extendedKeyUsage=serverAuth,clientAuth \
  -addext "subjectAltName=DNS:*.$name,DNS:*.$name.$1.svc,DNS:$name-client.$1.svc"
