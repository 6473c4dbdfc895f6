// Package platforms tests the Windows binary under Wine and the arm64 binary under qemu.
package platforms
