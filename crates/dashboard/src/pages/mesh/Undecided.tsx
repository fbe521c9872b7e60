// The devices that joined while their invitation was being withdrawn. specs/protocol/membership.md §5.

import { api } from "../../api";
import type { Mesh, MeshChange } from "../../schema";
import { Action } from "../../ui/buttons";
import { Card } from "../../ui/layout";
import { Foreign } from "../../ui/text";

export function Undecided({ mesh, onChanged }: { mesh: Mesh; onChanged: () => void }) {
  if (!mesh.undecided?.length || mesh.role === "member") return null;
  const change = (body: MeshChange) => api.POST("/v1/mesh", { body }).then(onChanged);
  return (
    <Card
      title="Admit these devices?"
      about="Each joined while its invitation was being withdrawn, and gets no service until you decide. Ask its owner whether it is theirs."
    >
      <ul class="list">
        {mesh.undecided.map(({ peer, name }) => (
          <li key={peer}>
            <p class="roomy">
              <Foreign text={name} />
            </p>
            <span class="row">
              <Action action={() => change({ admit: peer })}>Admit</Action>
              <Action action={() => change({ remove: peer })}>Remove</Action>
            </span>
          </li>
        ))}
      </ul>
    </Card>
  );
}
