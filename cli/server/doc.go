// Package server implements the commands that set up and run nodes: init, server and dev.
package server
