package timekeeper

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/ledger/timecert"
)

// Collectors are the numbers about time.
func (k *Keeper) Collectors() []prometheus.Collector {
	gauge := func(name, help string, f func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, f)
	}
	cert := func(f func(c *timecert.Certificate) float64) func() float64 {
		return func() float64 {
			r := k.result.Load()
			if r == nil || r.Certificate == nil {
				return 0
			}
			return f(r.Certificate)
		}
	}
	return []prometheus.Collector{
		k.handOvers, k.dissents,
		gauge("creto_time_certificate", "Number of the time certificate in force, as this node has applied it.",
			cert(func(c *timecert.Certificate) float64 { return float64(c.Number) })),
		gauge("creto_time_certificate_width_seconds", "Width of the interval that the certificate in force certifies.",
			cert(func(c *timecert.Certificate) float64 { return time.Duration(c.High - c.Low).Seconds() })),
		gauge("creto_time_ceiling_seconds", "How far this node's clock is below the ceiling for the next command; negative: what a leader with this clock stamps is STALE.",
			func() float64 { return k.headroom().Seconds() }),
		gauge("creto_time_clocks_agreeing", "Voters whose clocks agree with the certificate in force.",
			cert(func(c *timecert.Certificate) float64 { return float64(len(c.Members)) })),
		gauge("creto_time_tainted", "1 while an outside authority contradicts the ledger's time and two admins have not cleared it.", func() float64 {
			if r := k.result.Load(); r != nil && r.Tainted {
				return 1
			}
			return 0
		}),
		gauge("creto_time_own_max_error_seconds", "The most that this node's own clock may be off, as it says itself.", func() float64 {
			r, _ := k.Read()
			return r.MaxError.Seconds()
		}),
		gauge("creto_time_own_clock_agrees", "1 while the certificate in force agrees with this node's own clock.",
			cert(func(c *timecert.Certificate) float64 {
				if slices.Contains(c.Members, k.cfg.Node) {
					return 1
				}
				return 0
			})),
	}
}
