package limits

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A Meter is what a limit counts.
type Meter struct {
	Name       string
	Definition *cretov1.Meter // nil if there is none
}

// MoneyMeter returns a standard money meter such as cost_usd, without reading it.
func MoneyMeter(name string) Meter {
	return Meter{name, &cretov1.Meter{Standard: true, Aggregation: kind.Sum.String()}}
}

// ReadMeter reads a meter's definition. A missing one is no error.
func ReadMeter(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, name string) (Meter, error) {
	r, err := cretov1.NewCatalogServiceClient(conn).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant[:], Name: name})
	if err != nil && status.Code(err) != codes.NotFound {
		return Meter{Name: name}, fmt.Errorf("read meter %s: %w", name, err)
	}
	return Meter{name, r.GetMeter()}, nil
}

// Resolve returns the stored integer of a limit, and passes the warnings about it to warn. A plain
// number needs no permission to read meters, but then gets no warnings.
func Resolve(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, meter string, a Amount, warn func(string)) (uint64, error) {
	m, err := ReadMeter(ctx, conn, tenant, meter)
	if err != nil && a.Plain() {
		return a.number, nil
	} else if err != nil {
		return 0, err
	}
	n, err := a.Stored(m)
	if err != nil {
		return 0, err
	}
	for _, warning := range append(m.Warnings(), a.Doubt(m)) {
		if warning != "" {
			warn(warning)
		}
	}
	return n, nil
}

// InUnit formats a stored integer in the meter's unit.
func (m Meter) InUnit(stored uint64) string {
	text, _ := aggregate.Value{Num: new(big.Int).SetUint64(stored), Den: big.NewInt(1)}.Decimal(uint8(m.Definition.GetScale()))
	return text + " " + cmp.Or(m.Definition.GetUnit(), m.Name)
}

// Format formats a stored integer as money, in the unit of a meter with a scale, or else as it is.
func (m Meter) Format(stored uint64) string {
	// A tenant's own meter can have the name of a money meter, and another unit.
	if currency, ok := kind.MoneyCurrency(m.Name); ok && m.Definition.GetStandard() {
		return money.Format(stored, currency)
	}
	if m.Definition.GetScale() > 0 {
		return m.InUnit(stored)
	}
	return strconv.FormatUint(stored, 10)
}
