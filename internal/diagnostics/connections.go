package diagnostics

import "fmt"

// connectionFindings reports that the node rejects clients at the reader's address. A count of the
// connections could not tell, because the reader's own may have taken the last free place.
func (c *Cluster) connectionFindings() []Finding {
	flag := c.ExceededLimit
	if flag == "" {
		return nil
	}

	return []Finding{{
		Kind: ConnectionLimit, Lock: c.Self, Weight: 1040,
		Summary: "rejects new connections at " + flag,
		Text: fmt.Sprintf("%s has reached %s, so a new client at your address cannot acquire locks there.",
			c.Self, flag),
		Advice: fmt.Sprintf("Look for a client that leaks connections, or raise %s.", flag),
	}}
}
