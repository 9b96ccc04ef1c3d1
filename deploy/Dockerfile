# A node in a container. From the root of the repository:
#
#   docker build -f deploy/Dockerfile -t muster .
#   docker run -d --name muster --init --network host --gpus all --shm-size 8g \
#     -v muster:/var/lib/muster muster --join TOKEN
#   docker exec muster muster nodes
#
# Data loaders pass batches through /dev/shm, which has only 64 MB by default.
#
# It can rent machines of Amazon EC2: that program takes 8 GB of memory to build, and `--build-arg CLOUD=none` leaves it out.
#
# Experiments run inside this container: base the last stage on an image with what they need (CUDA, Python
# packages). When the container ends, so do they; on a host of your own the systemd unit beside this file is better.

ARG CLOUD=ec2

FROM node:26-bookworm-slim AS node

FROM rust:1.100-slim-bookworm AS source
RUN apt-get update \
 && apt-get install -y --no-install-recommends build-essential libatomic1 \
 && rm -rf /var/lib/apt/lists/*
COPY --from=node /usr/local/ /opt/node/
ENV PATH="/opt/node/bin:$PATH"
WORKDIR /source
COPY . .

# The cache is locked, so that this build and the next are not done at once: one compiler of the next takes 7 GB.
FROM source AS build
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/source/target,sharing=locked \
    cargo build --locked --release --package muster --bin muster \
 && install -m 0755 target/release/muster /usr/local/bin/muster

# Amazon's kit is built once: it stays in the cache when code of muster changes.
FROM source AS cloud-ec2
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/source/target,sharing=locked \
    cargo build --locked --release --jobs 1 --package provisioner-ec2 --features aws \
 && install -D -m 0755 target/release/provisioner-ec2 /cloud/provisioner-ec2

FROM debian:bookworm-slim AS cloud-none
RUN mkdir /cloud

FROM cloud-${CLOUD} AS cloud

FROM debian:bookworm-slim
# git: `muster run` inside the container captures checkouts with it. ca-certificates: clouds are spoken to by HTTPS.
# curl: `muster scale doctor` tries with it where machines get the program.
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates curl git python3 \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --system --home-dir /var/lib/muster --shell /usr/sbin/nologin muster \
 && install -d -o muster -g muster -m 0700 /var/lib/muster \
 && install -d -o muster -g muster -m 0755 /run/muster
COPY --from=build /usr/local/bin/muster /usr/local/bin/muster
COPY --from=cloud /cloud/ /usr/local/bin/
USER muster
VOLUME /var/lib/muster
# 7718: control plane, 7719: bulk plane; both TCP and UDP (QUIC).
EXPOSE 7718/tcp 7718/udp 7719/tcp 7719/udp
ENTRYPOINT ["muster", "up", "--data-dir", "/var/lib/muster", "--socket", "/run/muster/node.sock"]
