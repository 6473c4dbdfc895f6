package locktable

import "testing"

func TestTableThatHasDroppedASpentKeyIsSureOfNoKey(t *testing.T) {
	settings := testSettings()
	settings.MaxSpent = 2
	table := newTable(settings)

	apply(t, table, "acquire k1 set=a,b ttl=10", "release k1")
	if !table.NeverGranted(pad("other"), table.Now()) {
		t.Error("the table is not sure of a new key, although it remembers all spent keys")
	}

	apply(t, table, "acquire k2 set=a,b ttl=10", "release k2", "acquire k3 set=a,b ttl=10", "release k3")
	if table.NeverGranted(pad("k1"), table.Now()) {
		t.Error("the table claims that it has never granted a key that it has forgotten")
	}
}
