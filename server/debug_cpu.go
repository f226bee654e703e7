package server

import (
	"bytes"
	"fmt"
	"net/http"
	"net/netip"
	"runtime/pprof"
	"time"
)

const maxProfileDuration = 2 * time.Minute

// onLoopback reports whether only this machine can reach a listen address.
func onLoopback(address string) bool {
	a, err := netip.ParseAddrPort(address)
	return err == nil && a.Addr().IsLoopback()
}

// writeCPUProfile profiles the process for the request's duration and answers in pprof format.
func writeCPUProfile(w http.ResponseWriter, r *http.Request) error {
	text := r.URL.Query().Get("duration")
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 || d > maxProfileDuration {
		http.Error(w, fmt.Sprintf("invalid duration %q: use a value such as 10s, up to %v", text, maxProfileDuration), http.StatusBadRequest)
		return nil
	}
	// Without deadline support, the server's own write timeout applies.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(d + 10*time.Second))
	var profile bytes.Buffer
	if err := pprof.StartCPUProfile(&profile); err != nil {
		http.Error(w, "another CPU profile is running", http.StatusServiceUnavailable)
		return nil
	}
	select {
	case <-time.After(d):
	case <-r.Context().Done():
	}
	pprof.StopCPUProfile()
	w.Header().Set("Content-Type", "application/octet-stream")
	_, err = profile.WriteTo(w)
	return err
}
