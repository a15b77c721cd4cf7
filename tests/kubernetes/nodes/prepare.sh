#!/bin/bash
# prepare.sh DIR: installs the programs of a Kubernetes node. Needs root, debootstrap and micromamba.
#   DIR/root    the root file system of the control plane and the nodes
#   DIR/tools   Kubernetes and CoreDNS; DIR/tools/bin/kubectl is the client
#   DIR/images  image archives; each node imports those that are here when it starts
set -euo pipefail
mkdir -p "$1/images"
cd "$1"

micromamba create --quiet --yes --prefix "$PWD/tools" --channel conda-forge \
    kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3 coredns=1.8.4

rm -rf --one-file-system root
# In namespaces, so that no mount or process outlives a failure.
unshare --mount debootstrap --variant=minbase trixie root
cp /etc/apt/apt.conf.d/* root/etc/apt/apt.conf.d/
printf '#!/bin/sh\nexit 101\n' >root/usr/sbin/policy-rc.d
chmod +x root/usr/sbin/policy-rc.d
cp /etc/hosts /etc/resolv.conf root/etc/
DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork --kill-child chroot root sh -ec '
    mount -t proc proc /proc
    apt-get update -qq
    apt-get install -qq --no-install-recommends -o Dpkg::Options::=--force-unsafe-io etcd-server \
        containerd runc containernetworking-plugins catatonit iptables nftables conntrack iproute2 \
        procps openssl mount'
: >root/etc/resolv.conf
echo "127.0.0.1 localhost" >root/etc/hosts
touch complete
