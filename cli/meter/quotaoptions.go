package meter

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/kind"
)

// quotaOptions are the flags that "quota set" and "budget set" share.
type quotaOptions struct {
	mode, until, each, burst, carry, carryLeast, beyond, reason string
	anchor                                                      uint8
	thresholds                                                  []uint
	keep                                                        bool
	changed                                                     func(flag string) bool
}

func (o *quotaOptions) addFlags(c *cobra.Command) {
	f := c.Flags()
	o.changed = f.Changed
	f.BoolVar(&o.keep, "keep", false, "keep the options that you do not give, and the temporary raises")
	f.StringVar(&o.mode, "mode", "block", "block, overage, notify, observe or throttle")
	cmdenv.OneOf(c, "mode", "block", "overage", "notify", "observe", "throttle")
	f.Uint8Var(&o.anchor, "anchor", 0, "day of the month on which a monthly period starts (default 1)")
	f.UintSliceVar(&o.thresholds, "threshold", nil, "record a notice when usage reaches this percentage of the limit (repeatable)")
	f.StringVar(&o.until, "until", "", "with --mode observe, start blocking at this time (RFC 3339)")
	f.StringVar(&o.each, "each", "", "default limit for each direct subaccount without a quota (default: none)")
	f.StringVar(&o.burst, "burst", "", "with --mode throttle, the maximum burst (default: the limit)")
	f.StringVar(&o.carry, "carry", "", "maximum unused amount to carry over to the next period")
	f.StringVar(&o.carryLeast, "carry-least", "", "minimum amount to carry over to the next period")
	cmdenv.ReasonFlag(c, &o.reason)
	f.StringVar(&o.beyond, "beyond", "", "amount that each lease holder may overspend while the cluster is unreachable (default: none)")
}

// given returns the fields of the quota that the command line states.
func (o *quotaOptions) given() (fields []string) {
	for flag, field := range map[string]string{
		"mode": "Mode", "anchor": "Anchor", "threshold": "Thresholds", "until": "Until", "each": "Each", "burst": "Burst",
		"carry": "Carry.Max", "carry-least": "Carry.Min", "beyond": "Beyond",
	} {
		if o.changed(flag) {
			fields = append(fields, field)
		}
	}
	return fields
}

// parse copies the flags into b. amount parses each flag that is an amount.
func (o *quotaOptions) parse(b *kind.QuotaBody, amount func(flag, text string, to *uint64) error) error {
	b.Anchor, b.Reason, b.Carry = o.anchor, o.reason, new(kind.Carry)
	var ok bool
	if b.Mode, ok = kind.ParseMode(o.mode); !ok {
		return exit.UsageError(fmt.Errorf("--mode %q is not block, overage, notify, observe or throttle", o.mode))
	}
	if o.each != "" {
		b.Each = new(uint64)
	}
	for _, n := range []struct {
		flag, text string
		to         *uint64
	}{{"--each", o.each, b.Each}, {"--burst", o.burst, &b.Burst}, {"--carry", o.carry, &b.Carry.Max}, {"--carry-least", o.carryLeast, &b.Carry.Min}, {"--beyond", o.beyond, &b.Beyond}} {
		if n.text == "" {
			continue
		}
		if err := amount(n.flag, n.text, n.to); err != nil {
			return err
		}
	}
	for _, t := range o.thresholds {
		if t > kind.MaxThreshold {
			return exit.UsageError(fmt.Errorf("--threshold %d is more than %d percent", t, kind.MaxThreshold))
		}
		b.Thresholds = append(b.Thresholds, uint16(t))
	}
	slices.Sort(b.Thresholds)
	if o.until != "" {
		t, err := time.Parse(time.RFC3339, o.until)
		if err != nil {
			return exit.UsageError(fmt.Errorf("--until %q is not an RFC 3339 time", o.until))
		}
		b.Until = t.UnixNano()
	}
	return nil
}

// check validates a body from parse once its amounts are resolved, so that a usage error needs no
// connection. With --keep, that depends on the stored quota.
func (o *quotaOptions) check(b *kind.QuotaBody) error {
	if o.keep {
		return nil
	}
	return invalidAsUsage(checkQuota(b))
}

func checkQuota(b *kind.QuotaBody) error {
	if b.Carry != nil && *b.Carry == (kind.Carry{}) {
		b.Carry = nil
	}
	return b.Check()
}
