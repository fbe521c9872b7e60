#!/bin/sh
# Runs a command on a device 10.9.0.1, whose only neighbour is a web server at 10.9.0.2.
# It begins as the first process of new namespaces, so nothing outlives the tests.
set -eu
if [ -z "${NEIGHBOUR:-}" ]; then
  /usr/bin/python3 -m http.server --bind 0.0.0.0 8000 >/dev/null 2>&1 &
  NEIGHBOUR=$! exec unshare --net sh "$0" "$@"
fi
ip link set lo up
ip link add near type veth peer name far netns "$NEIGHBOUR"
ip address add 10.9.0.1/24 dev near
ip link set near up
nsenter --target "$NEIGHBOUR" --net sh -c 'ip address add 10.9.0.2/24 dev far; ip link set far up'
curl -so /dev/null --retry 20 --retry-delay 1 --retry-connrefused http://10.9.0.2:8000
# An automounter: it shows the folder `disk` at each path that a test writes to `mounts`.
# As under systemd, mounts propagate, though only among the namespaces of the tests.
mount --make-rshared /
mkdir -m 777 disk
mkfifo -m 666 mounts
while read -r path; do mount --bind disk "$path"; done <>mounts &
# A daemon leaves 256 MiB of any disk free.
mkdir small
mount -t tmpfs -o size=272m,mode=777 none small
# A program with its password. The tests own all of it, and may write only to `open`.
mount -t tmpfs none /usr/local/src
(
  cd /usr/local/src
  umask 022
  mkdir -p folder many/deep open
  echo secret | tee public file folder/file >many/deep/file
  seq -f many/%g 3000 | xargs touch
  chown -R --reference="$HOME" .
  chmod 600 file many/deep/file
  chmod 500 folder
  chmod 555 . many many/deep
)
# A daemon may inherit a descriptor by accident.
setpriv --inh-caps -all --ambient-caps -all "$@" 9<"$0"
