package invoice

import "github.com/creto-systems/creto/meter/kind"

// dimNotRecorded marks usage that cannot be priced, because its events had a property that a charge
// needs and that was not recorded as a dimension. Its value is the property's name.
const dimNotRecorded = "creto.not_recorded"

// omittedDim returns a priced dimension that an event had but did not record, or "".
func (m *meterOf) omittedDim(dims []kind.Dim) string {
	for _, d := range dims {
		switch d.Name {
		case dimNotRecorded: // carried over from an earlier period
			return d.Value
		case kind.DimOmitted:
			for _, name := range m.dims {
				if kind.Omitted(dims, name) {
					return name
				}
			}
		}
	}
	return ""
}

// NotRecorded returns the dimension that a price needs and that the usage did not log, or "".
func (u Unknown) NotRecorded() string { return u.Of[dimNotRecorded] }
