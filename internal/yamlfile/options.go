package yamlfile

// An Option says how to treat the values of a file that have two readings. Without options, every
// string is a name or a path. The options that take keys also apply to everything
// below those keys.
type Option func(*checker)

// A role is what a value is used for. It decides whether a second reading is harmful.
type role int

const (
	roleNameOrPath role = iota
	roleName
	rolePath
	roleText
	roleData
	roleCommand
	roleEnvironment
	roleAmount
	roleCount
)

func withRole(r role, keys []string) Option {
	return func(c *checker) {
		for _, key := range keys {
			c.roles[key] = r
		}
	}
}

// Name marks names that must equal another system's, such as the group /staff/contractors.
func Name(keys ...string) Option { return withRole(roleName, keys) }

// Text marks descriptions and other text that only people read.
func Text(keys ...string) Option { return withRole(roleText, keys) }

// Data marks test input, which can contain anything on purpose.
func Data(keys ...string) Option { return withRole(roleData, keys) }

// Command marks a program with its arguments. The program may expand variables itself.
func Command(keys ...string) Option { return withRole(roleCommand, keys) }

// Environment marks the variables of a child process, in a file that also has pass_env and env_files.
func Environment(keys ...string) Option { return withRole(roleEnvironment, keys) }

// Amount marks strings that hold a price. Decimal types and durations need no mark.
func Amount(keys ...string) Option { return withRole(roleAmount, keys) }

// Count marks decimals, or strings that hold one, that are usually whole and often in the thousands.
func Count(keys ...string) Option { return withRole(roleCount, keys) }

// Decimals reads every point as a decimal point, as a price book does. It still refuses a Count such as
// 1.000, which nobody writes for 1.
func Decimals() Option { return func(c *checker) { c.decimals = true } }

// Lenient takes a value with two readings as it is written. Use it for a file whose contents a cluster
// has already accepted.
func Lenient() Option { return func(c *checker) { c.lenient = true } }
