export async function sendReport(): Promise<void> {
	await fetch(process.env.WORK_URL!);
}
