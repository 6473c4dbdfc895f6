import { Core, type Settings } from "../call/core.js";
import type { Platform } from "../transport/platform.js";
import type { Delegate, NewDelegate } from "./delegation.js";
import { Keeper } from "./keeper.js";

/** The core of the application's client, with the keepers that renew its leases. */
export class RenewingCore extends Core {
	/** The keeper in the event loop. In Node, it is the backup of the one in the renewal thread. */
	readonly keeper: Keeper;
	/** Only Node has a renewal thread. */
	readonly delegate: Delegate | undefined;
	#hasWarnedOfRoute = false;

	constructor(platform: Platform, settings: Settings, newDelegate?: NewDelegate) {
		super(platform, settings);

		this.delegate = newDelegate?.(this);
		this.keeper = new Keeper(this, {
			isApplication: true,
			isBackup: () => this.delegate?.isActive ?? false,
			readMailbox: () => this.delegate?.receive(),
			onRenewal: () => this.delegate?.recordOwnRenewal(platform.now()),
			onRouteRejected: (warning) => this.warnOfRoute(warning),
		});
	}

	/** Logs the first rejection of the renewals' route, whichever keeper has met it. */
	warnOfRoute(warning: string): void {
		if (this.#hasWarnedOfRoute) return;

		this.#hasWarnedOfRoute = true;
		this.warn(warning);
	}

	override close(): Promise<void> {
		const closed = super.close(); // this ends the leases at once
		this.keeper.close();
		this.delegate?.close();
		return closed;
	}
}
