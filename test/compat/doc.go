// Package compat holds what released versions wrote, and shows that today's code still reads it: a node's data directory, the
// commands it applied with the state hash after each, and the files that verifiers and clients were given.
// It also compares the Go, protobuf, Python and TypeScript APIs, the CLI and the HTTP routes with
// those of the last release. README.md describes the fixtures and how to add one.
//
// testdata/VERSION has one folder for each release, made by make.sh with the code of that release. Nothing in such a folder is
// ever made anew: it stands for what people have on their disks.
package compat
