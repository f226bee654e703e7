// Package clitest provides fixtures and assertions for tests of the command line.
package clitest
