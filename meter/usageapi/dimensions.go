package usageapi

import (
	"context"
	"maps"
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// GetDimensions tells a client that signs its own usage which dimensions belong in the body, and
// the scales of its amounts.
func (s *Service) GetDimensions(ctx context.Context, req *cretov1.GetDimensionsRequest) (*cretov1.GetDimensionsResponse, error) {
	var link nhi.LinkID
	if n := copy(link[:], req.GetLinkId()); n != 0 && n != len(link) {
		return nil, status.Error(codes.InvalidArgument, "link_id is not a valid ID")
	}
	declared, err := s.Splitter(ctx, nhi.ID(req.GetTenant()), link).Read()
	if err != nil {
		return nil, err
	}
	if len(req.GetNames()) > 0 {
		return splitNames(declared, req), nil
	}
	resp := new(cretov1.GetDimensionsResponse)
	for _, meter := range slices.Sorted(maps.Keys(declared)) {
		resp.Declared = append(resp.Declared, &cretov1.DeclaredDimensions{Meter: meter, Names: declared[meter]})
	}
	return resp, s.View(ctx, nhi.ID(req.GetTenant()), cretov1.Consistency_CONSISTENCY_STALE, func(v ledger.View, _ *cretov1.ReadInfo) error {
		resp.Units = ownUnits(v) // the declarations were read behind a barrier
		return nil
	})
}

// ownUnits returns the meters whose amounts a client cannot write from the standard definitions.
func ownUnits(v ledger.View) (units []*cretov1.MeterUnit) {
	definitions, _ := catalog.List(v, "", math.MaxInt)
	for _, d := range definitions {
		if standard, _ := limits.StandardMeters(d.Name); !d.Standard && (d.Scale > 0 || standard.Definition != nil) {
			units = append(units, &cretov1.MeterUnit{Meter: d.Name, Unit: d.Unit, Scale: uint32(d.Scale)})
		}
	}
	return units
}

func splitNames(declared dimension.Declared, req *cretov1.GetDimensionsRequest) *cretov1.GetDimensionsResponse {
	var quantities []verify.Quantity
	for _, meter := range req.GetMeters() {
		quantities = append(quantities, verify.Quantity{Meter: meter})
	}
	resp := new(cretov1.GetDimensionsResponse)
	var undeclared []kind.Dim
	for _, name := range req.GetNames() {
		if !declared.Has(quantities, name) {
			resp.Undeclared, undeclared = append(resp.Undeclared, name), append(undeclared, kind.Dim{Name: name})
		}
	}
	if marker, _ := declared.Split(quantities, undeclared); len(marker) > 0 {
		resp.Omitted = marker[0].Value
	}
	return resp
}
