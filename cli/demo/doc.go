// Package demo implements the demo and load commands.
package demo
