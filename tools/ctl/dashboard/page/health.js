// Judges bricks, volumes and the cluster.
import {counted} from './format.js';

/** The share of space or inodes from which a brick is nearly full. The alert rules use the same. */
export const NEARLY_FULL = 0.9;

/** @param {Space} space */
export const spaceUsed = (space) => space.total_bytes ? 1 - space.free_bytes / space.total_bytes : null;

/** @param {Brick} brick */
export const inodesUsed = (brick) => brick.total_inodes ? 1 - brick.free_inodes / brick.total_inodes : null;

/** @param {Brick} brick */
export const isOnline = (brick) => brick.state === 'up' || brick.state === 'faulty';

/** @param {Brick} brick */
export const isMissing = (brick) => brick.state === 'down' || brick.state === 'silent';

/** @param {Brick} brick */
const isNearlyFull = (brick) => Math.max(spaceUsed(brick) || 0, inodesUsed(brick) || 0) > NEARLY_FULL;

/** @param {Brick} brick a device such as "tmpfs" names no single file system */
const fileSystemOf = (brick) => brick.device.startsWith('/') ? `${brick.host}:${brick.device}` : brick.id;

/** @param {Brick} brick */
const isOutOfSync = ({state, replica}) =>
  state === 'up' && replica !== undefined && replica.set_serves && !replica.joined;

/** @param {Brick} brick */
const isServed = (brick) => brick.replica ? brick.replica.set_serves : isOnline(brick);

/**
 * Keeps the fullest copy of each replica set, because that one limits it.
 * @param {Brick[]} bricks
 */
function oneCopyEach(bricks) {
  const copies = bricks.filter((brick) => isOnline(brick) && !(brick.replica && brick.replica.arbiter));
  copies.sort((a, b) => b.free_bytes - a.free_bytes);
  return [...new Map(copies.map((brick) => [brick.replica ? brick.replica.set : brick.id, brick])).values()];
}

/**
 * Counts each file system once. Bricks on one device with different sizes have quotas of their own.
 * @type {(bricks: Brick[]) => Space}
 */
export function spaceOf(bricks) {
  const copies = oneCopyEach(bricks);
  const distinct = [...new Map(copies.map((brick) => [`${fileSystemOf(brick)} ${brick.total_bytes}`, brick])).values()];
  return {
    total_bytes: distinct.reduce((sum, brick) => sum + brick.total_bytes, 0),
    free_bytes: distinct.reduce((sum, brick) => sum + brick.free_bytes, 0),
  };
}

/** @type {(brick: Brick) => Verdict} */
export function brickHealth(brick) {
  if (brick.state === 'stopped') return {text: 'stopped', tone: 'idle'};
  if (brick.state !== 'up') return {text: brick.state, tone: 'bad'};
  if (brick.leaving) return {text: 'leaving', tone: 'accent'};
  if (!isServed(brick)) return {text: 'not serving', tone: 'bad'};
  if (isOutOfSync(brick)) return {text: 'out of sync', tone: 'warn'};
  return isNearlyFull(brick) ? {text: 'nearly full', tone: 'warn'} : {text: 'up', tone: 'good'};
}

/** @type {(volume: Volume & {bricks: Brick[]}) => Verdict} */
export function volumeHealth({started, bricks}) {
  if (!started) return {text: 'stopped', tone: 'idle'};
  if (!bricks.every(isServed)) return {text: 'down', tone: 'bad'};
  if (bricks.every((brick) => brick.state === 'up' && !isOutOfSync(brick))) return {text: 'up', tone: 'good'};
  return {text: 'degraded', tone: bricks.every((brick) => brick.replica) ? 'warn' : 'bad'};
}

/**
 * Returns what is wrong, or the one verdict "Healthy".
 * @type {(overview: Overview, findings: Finding[]) => Verdict[]}
 */
export function clusterHealth({about, nodes, bricks}, findings) {
  /** @type {Verdict[]} */
  const faults = [];
  /** @type {(those: unknown[], noun: string, state: string, tone: Tone) => void} */
  const add = (those, noun, state, tone) => {
    if (those.length > 0) faults.push({text: `${counted(those.length, noun)} ${state}`, tone});
  };
  add(nodes.filter((node) => node.state === 'down'), 'node', 'down', 'bad');
  add(bricks.filter((brick) => brick.state === 'down'), 'brick', 'down', 'bad');
  add(bricks.filter((brick) => brick.state === 'silent'), 'brick', 'silent', 'bad');
  add(bricks.filter((brick) => brick.state === 'faulty'), 'disk', 'faulty', 'bad');
  const setsDown = new Set(bricks.flatMap(({replica}) => replica && !replica.set_serves ? [replica.set] : []));
  add([...setsDown], 'replica set', 'down', 'bad');
  add(bricks.filter(isOutOfSync), 'replica', 'out of sync', 'warn');
  if (about.from_files) faults.push({text: 'No voldmgmt', tone: 'warn'});
  else if (!about.quorum) faults.push({text: 'No quorum', tone: 'bad'});
  add(bricks.filter(isNearlyFull), 'brick', 'nearly full', 'warn');
  add(findings, 'finding', 'from doctor', findings.some((each) => each.severity === 'error') ? 'bad' : 'warn');
  return faults.length > 0 ? faults : [{text: 'Healthy', tone: 'good'}];
}
