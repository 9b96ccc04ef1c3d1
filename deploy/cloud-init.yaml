#cloud-config
# A cloud machine that joins by token. Replace what stands in @…@:
#   @TARBALL_URL@     where you keep the tarball for this architecture
#   @TARBALL_SHA256@  its SHA-256
#   @TOKEN@           from `muster token new --uses 1 --expires 30m` on any member
#
# The machine must reach a member at an address in the token, and members should reach its ports 7718 and 7719, TCP
# and UDP. User data is readable by whoever runs on the machine: hence the single use and the short life.
#
# This machine does not end by itself: you started it, and you stop it. Those that the cluster starts carry their own end
# (docs/providers.md).

packages: [curl, ca-certificates, git]

write_files:
  - path: /etc/default/muster
    permissions: "0600"
    content: |
      MUSTER_JOIN=@TOKEN@
      # A machine that comes and goes votes only as a last resort, and stores no replicas.
      MUSTER_LABELS='["cloud=yes"]'
      MUSTER_KEEPS_BLOBS=false

runcmd:
  - |
    set -e
    curl -fsSL -o /run/muster.tar.gz '@TARBALL_URL@'
    echo '@TARBALL_SHA256@  /run/muster.tar.gz' | sha256sum -c -
    tar -xf /run/muster.tar.gz -C /usr/local --strip-components 1 --no-overwrite-dir
    systemd-sysusers
    if [ -e /etc/apparmor.d/abi/4.0 ]; then
      cp /usr/local/share/muster/muster.apparmor /etc/apparmor.d/muster
      apparmor_parser --replace /etc/apparmor.d/muster
    fi
    systemctl daemon-reload
    systemctl enable --now muster.service
