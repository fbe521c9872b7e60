// The models that can chat: those of this device, and those that others share.
// specs/protocol/sharing.md.

import { answer, api } from "../../api";
import { count } from "../../format";
import type { Model, ModelHolder, SharedModel } from "../../schema";

export interface ChatModels {
  own: Model[];
  /** Chosen or not. */
  shared: SharedModel[];
}

/** A model that may get prompts. */
export interface Usable {
  /** A name can pass from an own model to a shared one, and this cannot. */
  key: string;
  name: string;
  shared?: SharedModel;
}

/** Asks no other device, unlike `/v1/models`. Shared models are those of the last search. */
export async function chatModels(): Promise<ChatModels> {
  const [own, shared] = await Promise.all([
    answer(api.GET("/v1/named-models")),
    answer(api.GET("/v1/shared-models", { params: { query: { cached: true } } })),
  ]);
  return {
    own: own.filter((model) => model.description.kind === "generate"),
    shared: shared.filter((model) => model.kind === "generate"),
  };
}

export function usableModels({ own, shared }: ChatModels): Usable[] {
  const chosen = shared.filter((model) => model.is_chosen);
  return [
    ...own.map(({ name }) => ({ key: `own/${name}`, name })),
    ...chosen.map((model) => ({ key: model.id, name: model.name, shared: model })),
  ];
}

/** The model for the next prompt. A shared one never takes the place of one that is gone. */
export function selected(models: Usable[], key?: string): Usable | undefined {
  const isDefault = ({ shared }: Usable) => !shared || (!key && shared.is_default);
  return models.find((model) => model.key === key) ?? models.find(isDefault);
}

export const tokenPrice = (nano: number) =>
  nano === 0 ? "no charge" : `${count(nano, "nano-credit")} for each token`;

export const highestPrice = (holders: ModelHolder[]) => Math.max(...holders.map((it) => it.price));

/** Who reads a conversation with these holders, and what it costs. */
export function terms(holders: ModelHolder[]): string {
  if (holders.length === 0) return "No host may answer.";
  const names = new Intl.ListFormat("en-GB").format(holders.map(({ name }) => name));
  const price = highestPrice(holders);
  const cost =
    price === 0 ? "It is free." : `A host that answers or checks gets up to ${tokenPrice(price)}.`;
  return `${names} can read and keep the whole conversation. ${cost}`;
}
