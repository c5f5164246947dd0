/**
 * The part of the replicated state that records alarms. An alarm makes the cluster reject certain writes,
 * because a member is out of space or its data is corrupt.
 */

import { type AlarmMember, type AlarmRequest, alarmAction, alarmType } from "../../codec/index.ts";

/**
 * The replicated set of active alarms (NOSPACE, CORRUPT), as pairs of member and type in the order in which
 * they were raised.
 */
export class Alarms {
  readonly #active = new Map<string, AlarmMember>();
  /** Number of active alarms of each type. It is kept separately because every write checks for alarms. */
  readonly #counts = new Map<number, number>();

  /**
   * Applies an Alarm request and returns the same list of alarms as etcd. ACTIVATE and DEACTIVATE return the
   * alarm that was raised or cleared. The list is empty when raising the type NONE or clearing an inactive
   * alarm. GET returns the active alarms of the requested type, or of all types for NONE.
   */
  apply(request: AlarmRequest): AlarmMember[] {
    const alarm: AlarmMember = { memberId: request.memberId, alarm: request.alarm };
    switch (request.action) {
      case alarmAction.activate:
        if (request.alarm === alarmType.none) return [];
        this.#add(alarm);
        return [alarm];
      case alarmAction.deactivate:
        if (!this.#active.delete(nameOf(alarm))) return [];
        this.#count(alarm.alarm, -1);
        return [alarm];
      default:
        return this.list().filter((each) => request.alarm === alarmType.none || each.alarm === request.alarm);
    }
  }

  get size(): number {
    return this.#active.size;
  }

  isActive(type: number): boolean {
    return (this.#counts.get(type) ?? 0) > 0;
  }

  /** Returns true if a CORRUPT alarm names this member, or names none because no majority has the same data. */
  isSuspect(memberId: bigint): boolean {
    return [memberId, 0n].some((id) => this.#active.has(nameOf({ memberId: id, alarm: alarmType.corrupt })));
  }

  list(): AlarmMember[] {
    return [...this.#active.values()];
  }

  restore(alarms: readonly AlarmMember[]): void {
    this.#active.clear();
    this.#counts.clear();
    for (const alarm of alarms) this.#add(alarm);
  }

  #add(alarm: AlarmMember): void {
    const name = nameOf(alarm);
    if (!this.#active.has(name)) this.#count(alarm.alarm, 1);
    this.#active.set(name, alarm);
  }

  #count(type: number, change: 1 | -1): void {
    this.#counts.set(type, (this.#counts.get(type) ?? 0) + change);
  }
}

function nameOf(alarm: AlarmMember): string {
  return `${alarm.memberId}:${alarm.alarm}`;
}
