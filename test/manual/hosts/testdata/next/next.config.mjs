// By default, next dev and next build ask the npm registry for newer versions.
export default { experimental: { agentUpgrade: false } };
