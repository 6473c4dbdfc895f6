//go:build !linux && !darwin && !windows

package supervise

// Signals is empty on this system.
type Signals struct{}

// Listen returns an empty Signals.
func Listen() *Signals { return &Signals{} }

// Until never calls f on this system.
func (*Signals) Until(f func()) (stop func() (called bool)) { return func() bool { return false } }

// AskedToStop is always false on this system.
func (*Signals) AskedToStop() bool { return false }

// ReraiseInterrupt does nothing on this system.
func (*Signals) ReraiseInterrupt() {}

// Run returns ErrUnsupported.
func Run(*Options, *Signals) (Outcome, error) { return Outcome{}, ErrUnsupported }

// WithoutSIGTTOU calls f.
func WithoutSIGTTOU(f func()) { f() }

// Supported reports whether Run works on this system.
func Supported() bool { return false }

// Check returns ErrUnsupported.
func Check([]string) (code int, err error) { return 0, ErrUnsupported }

// Guardian returns false on this system.
func Guardian() (code int, isGuardian bool) { return 0, false }
