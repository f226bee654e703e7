// Package compat holds what released versions wrote, and shows that today's code still reads it: data
// directories, backups, commands with the state hash after each, and evidence. It also compares the Go,
// protobuf, Python and TypeScript APIs, the CLI and the HTTP routes with those of the latest release.
//
// README.md describes the fixtures and how to add one. A released fixture is never regenerated: it
// stands for what people have on their disks.
package compat
