# The driver's image, for those who have Docker:
#
#   docker build -f deployments/container/Dockerfile -t apportion.dev/apportion:dev .
#
# With "docker buildx build --platform linux/amd64,linux/arm64" it is one for both
# architectures. "go run ./cmd/buildimage" in e2e makes the same image without Docker.

FROM --platform=$BUILDPLATFORM golang:1.26-bookworm AS build
# Programs for the other architecture are cross-compiled: an emulated compiler is slow.
ARG TARGETARCH
RUN case "$TARGETARCH" in amd64) cpu=x86_64;; arm64) cpu=aarch64;; *) echo "no $TARGETARCH" >&2; exit 1;; esac && \
    go env -w GOARCH="$TARGETARCH" CC="$cpu-linux-gnu-gcc" && \
    if [ "$TARGETARCH" != "$(dpkg --print-architecture)" ]; then \
      apt-get update && \
      apt-get install -y --no-install-recommends "gcc-$(echo $cpu | tr _ -)-linux-gnu" "libc6-dev-$TARGETARCH-cross"; \
    fi
WORKDIR /src
COPY go.mod go.sum ./
RUN --mount=type=cache,target=/go/pkg/mod go mod download
COPY . .
# What the programs answer to --version.
ARG VERSION=dev
# NVML's symbols are undefined until it is loaded. gRPC's tracing pages would make the
# plugin half as large again.
ENV CGO_ENABLED=1 CGO_LDFLAGS="-O2 -g -Wl,-z,lazy" GOFLAGS=-tags=grpcnotrace
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    go build -buildvcs=false -ldflags "-s -w -funcalign=16 -X apportion.dev/apportion/cmd/internal/command.version=$VERSION" -o /out/ \
      ./cmd/apportion-kubelet-plugin ./cmd/apportion-cdi-hook ./cmd/apportion-mps ./cmd/apportion-exporter ./cmd/apportion-webhook ./cmd/apportion-operator ./cmd/apportion-provisioner ./cmd/apportion
# What "apportion fake create" gives to fake nodes.
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    go build -buildvcs=false -buildmode=c-shared -ldflags "-s -w -funcalign=16 -extldflags=-Wl,-soname,libnvidia-ml.so.1" \
      -o /lib-out/libnvidia-ml.so ./pkg/fake/libnvidia-ml
# Static, as it runs on the host, whose C library may be another one.
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    go build -buildvcs=false -ldflags "-s -w -funcalign=16 -linkmode=external -extldflags=-static" \
      -o /out/ github.com/NVIDIA/nvidia-container-toolkit/cmd/nvidia-cdi-hook

# Has the C library that the programs and the host's libnvidia-ml.so.1 need.
FROM gcr.io/distroless/base-nossl-debian12
COPY --from=build /out/ /usr/bin/
COPY --from=build /lib-out/ /usr/lib/apportion/
ENTRYPOINT ["/usr/bin/apportion-kubelet-plugin"]
