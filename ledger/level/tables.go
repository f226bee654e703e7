package level

// The first table of each component's range. A table is the first byte of a key in the store. A
// range ends where the next begins.
const (
	LedgerTables    = 0x01
	RegistryTables  = 0x20
	MeterTables     = 0x30 // including the catalog and customers
	OversightTables = 0x40
	SandboxTables   = 0x50
	BillingTables   = 0x60
	StripeTables    = 0x68
	OutboxTables    = 0x70
	MessagingTables = 0x78
	ImportTables    = 0x80
	InvoicingTables = 0x84 // billing's second range
	InferenceTables = 0x88
	ApproverTables  = 0x8c // oversight's second range
	UpdateTables    = 0x90
	SharedTables    = 0x92 // from here on, any package can take a free table
)
