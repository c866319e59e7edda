# The image with all of Apportion's programs. build/image defines what it holds.

# Debian with Go and a C compiler. Podman needs the full name.
ARG GO_IMAGE=docker.io/library/golang:1.27-bookworm
# With scratch, the image gets Debian's C library, CA certificates and shell. Any other base must
# have its own, with a glibc that is no older than that of GO_IMAGE.
ARG BASE_IMAGE=scratch

FROM --platform=$BUILDPLATFORM ${GO_IMAGE} AS build
ARG TARGETARCH
RUN if [ -n "$TARGETARCH" ] && [ "$TARGETARCH" != "$(go env GOHOSTARCH)" ]; then \
      apt-get update && apt-get install -y --no-install-recommends "crossbuild-essential-$TARGETARCH"; \
    fi

ARG GOPROXY
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download

ARG BASE_IMAGE
ARG VERSION
# The commit that the programs report, since .git is not copied.
ARG COMMIT
COPY . .
RUN go run -C build -trimpath ./cmd/release layer -arch "$TARGETARCH" -base "$BASE_IMAGE" -version "$VERSION" -commit "$COMMIT" -o /tmp/layer.tar \
 && mkdir /layer && tar -xpf /tmp/layer.tar -C /layer && rm /tmp/layer.tar

FROM ${BASE_IMAGE}
COPY --from=build /layer/ /
ENV PATH=/usr/bin:/bin
ENTRYPOINT ["/usr/bin/apportion-kubelet-plugin"]
