defmodule Initials do
  @moduledoc "Abbreviates names."

  @doc "Returns the first letter of each word, in uppercase."
  def from_name(name) do
    name |> String.split() |> Enum.map_join(&String.first/1) |> String.upcase()
  end
end
