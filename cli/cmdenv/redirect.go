package cmdenv

import "io"

// WithOutput returns an Env for printing to w, with the same settings and names as env.
func (env *Env) WithOutput(w io.Writer) *Env {
	out := &Env{Out: w, Err: w, Getenv: env.Getenv, Settings: env.Settings, labels: env.labels, meters: env.meters}
	out.connected.Store(env.connected.Load())
	return out
}
