#!/bin/sh
# Runs a muster node on a rented machine. The first thing is the machine's own end.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
l=/usr/local/lib/muster b=/usr/local/bin/muster h=@SHA256@
mkdir -p $l && chmod 700 $l && cd $l || shutdown -h now
# The seconds after boot at which it ends are in /run/muster/end; its node pushes them forward.
cat >end <<'E'
f=/run/muster/end
now() { read -r s s2 </proc/uptime; echo "${s%.*}"; }
mkdir -p /run/muster
while :; do
  [ -s $f ] || echo $(($(now) + @SECONDS@)) >$f
  read -r e <$f
  [ "$(now)" -lt "${e:-0}" ] || shutdown -h now
  sleep 5
done
E
cat >up <<'E'
export HOME=/root MUSTER_SELF_END=@SECONDS@s MUSTER_SELF_END_FILE=/run/muster/end
# The instance store of a Deep Learning image is faster than the system disk. A node stays on the disk where it began.
s=/opt/dlami/nvme
free() { df -Pk $1 | awk 'END { print $4 }'; }
if [ ! -e /var/lib/muster/node.key ] && mountpoint -q $s; then
  [ ! -d $s/muster ] && [ "$(free $s)" -lt "$(free /var/lib)" ] || export MUSTER_DATA_DIR=$s/muster
fi
@VARIABLES@
# Started again from here, in the node's leaf: systemd before 254 cannot while attempts run.
c=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)
case $c in */muster-up.service) [ -d $c ] && mkdir -p $c/node && echo $$ >$c/node/cgroup.procs; esac
trap 'kill $!; wait; exit 0' TERM
until /usr/local/bin/muster @ARGUMENTS@ & wait $!; do sleep 2; done
E
# start NAME RESTART [WANTS AFTER]: now, and at each boot. It does not wait: those units may be waiting for cloud-init.
start() {
  if [ ! -d /run/systemd/system ]; then
    setsid sh $l/"$1" </dev/null &
    return
  fi
  cat >/etc/systemd/system/muster-"$1".service <<E
[Unit]
Wants=$3
After=$3 $4
StartLimitIntervalSec=0
[Service]
ExecStart=/bin/sh $l/$1
Restart=$2
RestartSec=2
KillMode=process
OOMPolicy=continue
Delegate=yes
LimitNOFILE=65536
LimitMEMLOCK=infinity
TasksMax=infinity
StandardOutput=journal+console
StandardError=journal+console
[Install]
WantedBy=multi-user.target
E
  systemctl daemon-reload
  systemctl enable --now --no-block muster-"$1"
}
start end always
ok() { echo "$h  $1" | sha256sum -c >/dev/null 2>&1; }
# try PROGRAM…: has it make the file `new`, unless the right one is there.
try() {
  ok $b && return
  "$@" && ok new && chmod 755 new && mkdir -p ${b%/*} && mv new $b && return
  echo "muster: not by $1"
}
get() { try curl -fsSL -m 600 -o new "$1"; try wget -qO new "$1"; }
n=0
until ok $b; do
  n=$((n + 1))
  [ $n = 1 ] || sleep $n
@SOURCES@
done
# Built for another architecture or a newer glibc: the console says which.
$b --version || { shutdown -h now; exit 1; }
echo "muster: starting the node"
start up on-failure network-online.target 'nvidia-fabricmanager.service dlami-nvme.service'
