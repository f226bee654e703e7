# Run `make sandbox-controller`, then build with the directory bin as the context.
FROM scratch
COPY creto-sandbox-controller /
USER 65532
ENTRYPOINT ["/creto-sandbox-controller"]
